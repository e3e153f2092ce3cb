import{n as e}from"./rolldown-runtime-WkwZ5CU-.js";import{C as t,D as n,O as r,_ as i,a,k as o,m as s,p as c,x as l}from"./libraries-D-TrkPtw.js";import{$ as u,Ct as d,Ht as f,Jt as p,Kt as m,Ln as h,Rn as g,St as _,Ut as v,Yt as y,Zn as b,Zt as x,lt as S,or as C,pt as ee,rr as w}from"./shared-Cz96lz1R.js";/* empty css                  */import{t as T}from"./Reason-DrDvciB9.js";import{a as te,i as E,r as ne,t as re}from"./CodeArea-DiH1dXmJ.js";import{i as D,t as O}from"./RecordRows-DhsWWCke.js";import{a as k,c as A,i as j,o as M,s as N}from"./requests-DisGcUwd.js";var P=e(o(),1),F=r(),I=`Could not apply the pipeline`;function ie({draft:e,plan:t,isNew:r,onClose:a}){let{name:o}=e,s=n(),c=i(),f=l({mutationFn:()=>k(e,{replay:t.needs_replay}),onSuccess:()=>s.invalidateQueries({refetchType:`none`})}),m=()=>f.mutate(void 0,{onSuccess:()=>void c({to:`/pipelines/$pipeline`,params:{pipeline:o},ignoreBlocker:!0})}),h=f.isPending||f.isSuccess;return r&&t.action!==`create`?(0,F.jsxs)(_,{title:`The name is taken`,onClose:a,children:[(0,F.jsxs)(`p`,{children:[`A pipeline named `,(0,F.jsx)(`b`,{className:`wrap`,children:o}),` exists already. Choose another name, or edit that pipeline.`]}),(0,F.jsx)(`form`,{method:`dialog`,className:`controls`,children:(0,F.jsx)(`button`,{type:`submit`,className:`button primary`,children:`Back to the text`})})]}):t.needs_replay||t.loses_state.length>0?(0,F.jsxs)(u,{title:`Apply and lose state`,name:o,action:t.needs_replay?`Apply and replay`:`Apply`,failure:I,error:f.error,isPending:h,details:(0,F.jsx)(R,{plan:t}),onConfirm:m,onClose:a,children:[`This change cannot keep the state.`,t.needs_replay&&` Every step starts empty, and the input is read again. The new results follow the earlier ones.`]}):(0,F.jsxs)(_,{title:`Plan`,onClose:a,children:[(0,F.jsx)(`p`,{children:L(t)}),(0,F.jsx)(R,{plan:t}),f.isError&&(0,F.jsx)(p,{error:f.error,title:I}),(0,F.jsx)(d,{children:(0,F.jsx)(`button`,{type:`button`,className:`button primary`,disabled:h,onClick:m,children:`Apply`})})]})}function L({action:e}){return e===`create`?`This creates the pipeline and starts it.`:e===`none`?`Nothing changes in how the pipeline runs.`:`This changes the pipeline. Its state and positions are kept.`}function R({plan:{action:e,changes:t,loses_state:n,create_topics:r,warnings:i}}){let a=r.map(({name:e,partitions:t,internal:n})=>`\`${e}\` with ${C(t,`partition`)}${n?` (internal)`:``}`);return(0,F.jsxs)(`div`,{className:`plan`,"data-plan":e,children:[(0,F.jsx)(z,{title:`State that is lost`,items:n}),(0,F.jsx)(z,{title:`Changes`,items:t}),(0,F.jsx)(z,{title:`New topics`,items:a}),[...new Set(i)].map(e=>(0,F.jsx)(m,{tone:`warn`,children:f(e)},e))]})}function z({title:e,items:t}){return t.length===0?null:(0,F.jsxs)(F.Fragment,{children:[(0,F.jsx)(`h3`,{children:e}),(0,F.jsx)(`ul`,{children:[...new Set(t)].map(e=>(0,F.jsx)(`li`,{children:f(e)},e))})]})}var B=[[`3`,`3 records`],[`10`,`10 records`],[`100`,`100 records`]];function V({preview:{errors:e,warnings:t,input:n,steps:r}}){let[i,a]=(0,P.useState)(`3`);return e.length>0?(0,F.jsx)(v,{children:`Records appear when the text has no errors.`}):(0,F.jsxs)(`div`,{className:`samples`,children:[[...new Set(t)].map(e=>(0,F.jsx)(m,{tone:`warn`,children:(0,F.jsx)(`span`,{className:`wrap`,children:f(e)})},e)),n.length===0?(0,F.jsx)(v,{children:`The input has no records to try the steps on. Produce some, and they appear here.`}):(0,F.jsxs)(F.Fragment,{children:[(0,F.jsx)(b,{label:`Records shown for each step`,value:i,options:B,onChange:a}),(0,F.jsx)(H,{id:`input`,title:`Input`,records:n,rejected:[],limit:Number(i)}),r.map(e=>(0,F.jsx)(H,{id:String(e.index),title:`After ${D(e)}, line ${e.line}`,records:e.records,rejected:e.rejected,limit:Number(i)},e.index))]})]})}function H({id:e,title:t,records:n,rejected:r,limit:i}){let a=r.slice(0,i).map(({reason:e,record:t},n)=>Object.assign(U(t,n),{reason:e}));return(0,F.jsxs)(`div`,{"data-sample":e,"data-records":n.length,"data-rejected":r.length,children:[(0,F.jsxs)(`div`,{className:`controls`,children:[(0,F.jsx)(`h3`,{className:`wrap`,children:t}),(0,F.jsx)(`span`,{className:`quiet`,children:C(n.length,`record`)}),r.length>0&&(0,F.jsxs)(x,{tone:`warn`,children:[w(r.length),` rejected`]})]}),n.length>0&&(0,F.jsx)(O,{label:t,rows:n.slice(0,i).map(U),isWindowed:n.some(({window:e})=>e)}),a.length>0&&(0,F.jsx)(O,{label:`${t}: rejected`,rows:a,isWindowed:r.some(({record:e})=>e.window),below:({reason:e})=>(0,F.jsx)(`span`,{className:`wrap`,children:(0,F.jsxs)(x,{tone:`warn`,children:[`Rejected: `,(0,F.jsx)(T,{text:e})]})})})]})}function U({key:e,value:t,timestamp_ms:n,window:r},i){return{id:i,key:e??null,value:t??null,start:r?.start_ms??n??null}}var W=400;function G({name:e,saved:n,modules:r,isNew:i,children:a}){let[o,s]=(0,P.useState)(n),c=(0,P.useRef)(null),u=t(j({name:K(e),text:K(o),modules:r})),d=u.data?.preview,f=l({mutationFn:e=>k(e,{dry_run:!0})}),m=u.data?.text===o,h=f.variables?.text===o&&f.variables.name===e,_=h?N(f.error):[],v=_.length>0?_:d?.errors??[],b=_.length>0||m,x=e=>{s(e),f.reset()},S=e=>{c.current!==null&&ne(c.current,e)};return(0,F.jsxs)(F.Fragment,{children:[(0,F.jsxs)(`div`,{className:`split even`,"data-preview":m?`current`:`stale`,children:[(0,F.jsxs)(`form`,{className:`draft`,onSubmit:t=>{t.preventDefault(),f.isPending||f.mutate({name:e,text:o,modules:r})},children:[a,(0,F.jsx)(re,{ref:c,label:`Text`,text:o,errors:b?v:[],onChange:x}),(0,F.jsxs)(`div`,{"aria-live":`polite`,children:[(0,F.jsx)(q,{errors:v,text:b?o:null,onEdit:S}),(0,F.jsx)(J,{steps:d?.steps??[],text:m?o:null,onEdit:S})]}),h&&f.isError&&_.length===0&&(0,F.jsx)(p,{error:f.error,title:`Could not plan the pipeline`}),(0,F.jsxs)(`p`,{className:`controls`,children:[(0,F.jsx)(`button`,{type:`submit`,className:`button primary`,"aria-disabled":f.isPending,children:`Review the plan`}),_.length>0&&(0,F.jsx)(`span`,{className:`bad`,role:`alert`,children:`Correct the errors first.`})]})]}),(0,F.jsxs)(g,{title:`Preview`,summary:`The latest input records after each step. Nothing is written.`,children:[(0,F.jsx)(y,{query:u,what:`the preview`}),d!==void 0&&(0,F.jsx)(V,{preview:d})]})]}),h&&f.isSuccess&&(0,F.jsx)(ie,{draft:f.variables,plan:f.data,isNew:i,onClose:()=>f.reset()}),(0,F.jsx)(oe,{isChanged:o!==n})]})}function K(e){let[t,n]=(0,P.useState)(e);return(0,P.useEffect)(()=>{let t=setTimeout(()=>n(e),W);return()=>clearTimeout(t)},[e]),t}function q({errors:e,text:t,onEdit:n}){return e.map(({line:e,column:r,message:i,corrected_line:a},o)=>(0,F.jsxs)(m,{tone:`bad`,action:typeof a==`string`&&(0,F.jsxs)(`button`,{type:`button`,className:`button`,disabled:t===null,onClick:()=>n(te(t??``,e,a)),children:[`Correct line `,e]}),children:[(0,F.jsxs)(`p`,{className:`wrap`,"data-error":`${e}:${r}`,children:[(0,F.jsx)(Y,{line:e,column:r,text:t,onEdit:n}),` `,f(i)]}),typeof a==`string`&&(0,F.jsx)(`pre`,{children:a})]},o))}function J({steps:e,text:t,onEdit:n}){return e.filter(({rejected:e})=>e.length>0).map(e=>(0,F.jsx)(m,{tone:`warn`,children:(0,F.jsxs)(`p`,{className:`wrap`,"data-rejecting":e.line,children:[(0,F.jsx)(Y,{line:e.line,text:t,onEdit:n}),` `,D(e),` rejects `,C(e.rejected.length,`record`),` of the preview. First reason: `,(0,F.jsx)(T,{text:e.rejected[0]?.reason})]})},e.index))}function Y({line:e,column:t,text:n,onEdit:r}){return(0,F.jsxs)(`button`,{type:`button`,className:`name result-key`,title:`Go to this place`,disabled:n===null,onClick:()=>{let i=E(n??``,e,t??1);r({from:i,to:i,insert:``,selection:[i,i]})},children:[`Line `,e,t!==void 0&&`, column ${t}`,`:`]})}var X=({search:e})=>`recipe`in e?e.recipe:void 0;function ae({current:e,next:t}){return e.pathname!==t.pathname||X(e)!==X(t)}function oe({isChanged:e}){let t=a({shouldBlockFn:ae,disabled:!e,withResolver:!0});return t.status===`blocked`?(0,F.jsxs)(_,{title:`Discard your changes?`,onClose:t.reset,children:[(0,F.jsx)(`p`,{children:`The text has changes that are not applied.`}),(0,F.jsx)(d,{children:(0,F.jsx)(`button`,{type:`button`,className:`button danger`,onClick:t.proceed,children:`Discard changes`})})]}):null}var Z=[{id:`count`,title:`Count per minute`,text:`# Replace the topics and fields with your own.
from: orders
idle_after: 10s
steps:
  - key: value.country
  - aggregate:
      name: per-minute
      window: { type: tumbling, size: 1m, grace: 10s }
      emit: update
      fields:
        orders: count()
        revenue: sum(value.total)
to: orders-per-minute
`},{id:`route`,title:`Filter and route`,text:`# Large orders leave at the route. The others reach the output.
from: orders
steps:
  - filter: value.total > 0
  - route:
      - when: value.total >= 1000
        to: large-orders
to: small-orders
`},{id:`enrich`,title:`Enrich`,text:`# The topic of a lookup is compacted, and has one record for each key.
from: orders
steps:
  - lookup:
      topic: countries
      key: value.country
      as: country_details
to: enriched-orders
`},{id:`sessions`,title:`Sessions`,text:`# A customer's session ends after 30 minutes without an order.
from: orders
idle_after: 1m
steps:
  - key: value.customer
  - aggregate:
      name: visits
      window: { type: session, gap: 30m }
      emit: final
      fields:
        orders: count()
        spent: sum(value.total)
to: customer-sessions
`},{id:`dedupe`,title:`Remove duplicates`,text:`# Keeps the first order with each id within an hour.
from: orders
steps:
  - dedupe:
      by: value.id
      within: 1h
to: unique-orders
`},{id:`alert`,title:`Alert on a threshold`,text:`# Reports customers with more than ten orders in five minutes.
from: orders
idle_after: 10s
steps:
  - key: value.customer
  - aggregate:
      name: recent
      window: { type: tumbling, size: 5m }
      emit: final
      fields:
        orders: count()
  - filter: value.orders > 10
to: order-alerts
`}],se=c(`/pipelines/-/new`),ce=c(`/pipelines/$pipeline/edit`),Q=`Nothing changes until you have reviewed the plan and applied it.`,$=`[A-Za-z0-9_\\-]+`,le={};function ue(){let{recipe:e}=se.useSearch(),t=Z.find(({id:t})=>t===e)??Z[0],[n,r]=(0,P.useState)(``),i=RegExp(`^${$}$`).test(n);return(0,F.jsxs)(F.Fragment,{children:[(0,F.jsx)(h,{title:`New pipeline`,parent:(0,F.jsx)(s,{to:`/pipelines`,children:`Pipelines`}),summary:Q}),(0,F.jsxs)(`nav`,{className:`controls recipes`,"aria-label":`Recipes`,children:[(0,F.jsx)(`span`,{className:`quiet`,children:`Start from`}),Z.map(({id:e,title:n})=>(0,F.jsx)(s,{className:e===t.id?`button chosen`:`button`,from:`/pipelines/-/new`,search:t=>({...t,recipe:e}),replace:!0,children:n},e))]}),(0,F.jsx)(G,{name:i?n:``,saved:t.text,modules:le,isNew:!0,children:(0,F.jsx)(ee,{label:`Name`,hint:`Letters, digits, underscore and hyphen`,children:e=>(0,F.jsx)(`input`,{...e,required:!0,pattern:$,autoComplete:`off`,value:n,onChange:e=>r(e.target.value)})})},e)]})}function de(){let{pipeline:e}=ce.useParams(),n=t({...A(e),refetchOnMount:`always`}),r=t({...M(e),refetchOnMount:`always`}),[i,a]=(0,P.useState)(null);return i===null&&n.isSuccess&&n.isFetchedAfterMount&&r.isSuccess&&r.isFetchedAfterMount&&a({text:n.data,modules:r.data.modules}),(0,F.jsxs)(F.Fragment,{children:[(0,F.jsx)(h,{title:`Edit`,parent:(0,F.jsx)(S,{pipeline:e}),documentTitle:[`Edit`,e,`Pipelines`],summary:Q}),i===null?(0,F.jsx)(y,{query:n.isSuccess?r:n,what:`the pipeline`,children:(0,F.jsx)(s,{className:`button`,to:`/pipelines`,children:`All pipelines`})}):(0,F.jsxs)(F.Fragment,{children:[n.data!==i.text&&(0,F.jsx)(m,{tone:`warn`,children:`The pipeline has changed since you opened it. Applying your text undoes that change.`}),(0,F.jsx)(G,{name:e,saved:i.text,modules:{...i.modules,...r.data?.modules},isNew:!1})]})]})}export{de as EditPipelinePage,ue as NewPipelinePage};