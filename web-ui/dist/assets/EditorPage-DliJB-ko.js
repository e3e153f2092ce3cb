import{n as e}from"./rolldown-runtime-WkwZ5CU-.js";import{A as t,O as n,S as r,a as i,h as a,k as o,m as s,v as c,w as l}from"./libraries-B_0EHeRD.js";import{$t as u,Dt as d,Et as f,Gn as p,Kn as m,Xt as h,Yt as g,ar as _,dr as v,et as y,hr as b,in as x,mt as ee,nn as S,tn as C,ut as w,v as T}from"./shared-Cnl-3BGo.js";/* empty css                  */import{t as E}from"./Reason-B76a3nKC.js";import{a as te,i as D,r as O,t as ne}from"./CodeArea-DaGWIjS4.js";import{i as k,t as A}from"./RecordRows-CoP9IYqa.js";import{a as j,c as M,i as N,o as P,s as re}from"./requests-DvWqGEIY.js";var F=e(t(),1),I=o(),L=`Could not apply the pipeline`;function R({draft:e,plan:t,isNew:i,onClose:a}){let{name:o}=e,s=n(),l=c(),u=r({mutationFn:()=>j(e,{replay:t.needs_replay}),onSuccess:()=>s.invalidateQueries({refetchType:`none`})}),p=()=>u.mutate(void 0,{onSuccess:()=>void l({to:`/pipelines/$pipeline`,params:{pipeline:o},ignoreBlocker:!0})}),m=u.isPending||u.isSuccess;return i&&t.action!==`create`?(0,I.jsxs)(f,{title:`The name is taken`,onClose:a,children:[(0,I.jsxs)(`p`,{children:[`A pipeline named `,(0,I.jsx)(`b`,{className:`wrap`,children:o}),` exists already. Choose another name, or edit that pipeline.`]}),(0,I.jsx)(`form`,{method:`dialog`,className:`controls`,children:(0,I.jsx)(`button`,{type:`submit`,className:`button primary`,children:`Back to the text`})})]}):t.needs_replay||t.loses_state.length>0?(0,I.jsxs)(y,{title:`Apply and lose state`,name:o,action:t.needs_replay?`Apply and replay`:`Apply`,failure:L,error:u.error,isPending:m,details:(0,I.jsx)(B,{plan:t}),onConfirm:p,onClose:a,children:[`This change cannot keep the state.`,t.needs_replay&&` Every step starts empty, and the input is read again. The new results follow the earlier ones.`]}):(0,I.jsxs)(f,{title:`Plan`,onClose:a,children:[(0,I.jsx)(`p`,{children:z(t)}),(0,I.jsx)(B,{plan:t}),u.isError&&(0,I.jsx)(C,{error:u.error,title:L}),(0,I.jsx)(d,{children:(0,I.jsx)(`button`,{type:`button`,className:`button primary`,disabled:m,onClick:p,children:`Apply`})})]})}function z({action:e}){return e===`create`?`This creates the pipeline and starts it.`:e===`none`?`Nothing changes in how the pipeline runs.`:`This changes the pipeline. Its state and positions are kept.`}function B({plan:{action:e,changes:t,loses_state:n,create_topics:r,warnings:i}}){let a=r.map(({name:e,partitions:t,internal:n})=>`\`${e}\` with ${b(t,`partition`)}${n?` (internal)`:``}`);return(0,I.jsxs)(`div`,{className:`plan`,"data-plan":e,children:[(0,I.jsx)(V,{title:`State that is lost`,items:n}),(0,I.jsx)(V,{title:`Changes`,items:t}),(0,I.jsx)(V,{title:`New topics`,items:a}),[...new Set(i)].map(e=>(0,I.jsx)(u,{tone:`warn`,children:g(e)},e))]})}function V({title:e,items:t}){return t.length===0?null:(0,I.jsxs)(I.Fragment,{children:[(0,I.jsx)(`h3`,{children:e}),(0,I.jsx)(`ul`,{children:[...new Set(t)].map(e=>(0,I.jsx)(`li`,{children:g(e)},e))})]})}var H=[[`3`,`3 records`],[`10`,`10 records`],[`100`,`100 records`]];function U({preview:{errors:e,warnings:t,input:n,steps:r}}){let[i,a]=(0,F.useState)(`3`);return e.length>0?(0,I.jsx)(h,{children:`Records appear when the text has no errors.`}):(0,I.jsxs)(`div`,{className:`samples`,children:[[...new Set(t)].map(e=>(0,I.jsx)(u,{tone:`warn`,children:(0,I.jsx)(`span`,{className:`wrap`,children:g(e)})},e)),n.length===0?(0,I.jsx)(h,{children:`The input has no records to try the steps on. Produce some, and they appear here.`}):(0,I.jsxs)(I.Fragment,{children:[(0,I.jsx)(_,{label:`Records shown for each step`,value:i,options:H,onChange:a}),(0,I.jsx)(W,{id:`input`,title:`Input`,records:n,rejected:[],limit:Number(i)}),r.map(e=>(0,I.jsx)(W,{id:String(e.index),title:`After ${k(e)}, line ${e.line}`,records:e.records,rejected:e.rejected,limit:Number(i)},e.index))]})]})}function W({id:e,title:t,records:n,rejected:r,limit:i}){let a=r.slice(0,i).map(({reason:e,record:t},n)=>Object.assign(G(t,n),{reason:e}));return(0,I.jsxs)(`div`,{"data-sample":e,"data-records":n.length,"data-rejected":r.length,children:[(0,I.jsxs)(`div`,{className:`controls`,children:[(0,I.jsx)(`h3`,{className:`wrap`,children:t}),(0,I.jsx)(`span`,{className:`quiet`,children:b(n.length,`record`)}),r.length>0&&(0,I.jsxs)(x,{tone:`warn`,children:[v(r.length),` rejected`]})]}),n.length>0&&(0,I.jsx)(A,{label:t,rows:n.slice(0,i).map(G),isWindowed:n.some(({window:e})=>e)}),a.length>0&&(0,I.jsx)(A,{label:`${t}: rejected`,rows:a,isWindowed:r.some(({record:e})=>e.window),below:({reason:e})=>(0,I.jsx)(`span`,{className:`wrap`,children:(0,I.jsxs)(x,{tone:`warn`,children:[`Rejected: `,(0,I.jsx)(E,{text:e})]})})})]})}function G({key:e,value:t,timestamp_ms:n,window:r},i){return{id:i,key:e??null,value:t??null,start:r?.start_ms??n??null}}function K({name:e,saved:t,modules:n,isNew:i,children:a}){let[o,s]=(0,F.useState)(t),c=(0,F.useRef)(null),u=l(N({name:T(e),text:T(o),modules:n})),d=u.data?.preview,f=r({mutationFn:e=>j(e,{dry_run:!0})}),p=u.data?.text===o,h=f.variables?.text===o&&f.variables.name===e,g=h?re(f.error):[],_=g.length>0?g:d?.errors??[],v=g.length>0||p,y=e=>{s(e),f.reset()},b=e=>{c.current!==null&&O(c.current,e)};return(0,I.jsxs)(I.Fragment,{children:[(0,I.jsxs)(`div`,{className:`split even`,"data-preview":p?`current`:`stale`,children:[(0,I.jsxs)(`form`,{className:`draft`,onSubmit:t=>{t.preventDefault(),f.isPending||f.mutate({name:e,text:o,modules:n})},children:[a,(0,I.jsx)(ne,{ref:c,label:`Text`,text:o,errors:v?_:[],onChange:y}),(0,I.jsxs)(`div`,{"aria-live":`polite`,children:[(0,I.jsx)(q,{errors:_,text:v?o:null,onEdit:b}),(0,I.jsx)(J,{steps:d?.steps??[],text:p?o:null,onEdit:b})]}),h&&f.isError&&g.length===0&&(0,I.jsx)(C,{error:f.error,title:`Could not plan the pipeline`}),(0,I.jsxs)(`p`,{className:`controls`,children:[(0,I.jsx)(`button`,{type:`submit`,className:`button primary`,"aria-disabled":f.isPending,children:`Review the plan`}),g.length>0&&(0,I.jsx)(`span`,{className:`bad`,role:`alert`,children:`Correct the errors first.`})]})]}),(0,I.jsxs)(m,{title:`Preview`,summary:`The latest input records after each step. Nothing is written.`,children:[(0,I.jsx)(S,{query:u,what:`the preview`}),d!==void 0&&(0,I.jsx)(U,{preview:d})]})]}),h&&f.isSuccess&&(0,I.jsx)(R,{draft:f.variables,plan:f.data,isNew:i,onClose:()=>f.reset()}),(0,I.jsx)(ae,{isChanged:o!==t})]})}function q({errors:e,text:t,onEdit:n}){return e.map(({line:e,column:r,message:i,corrected_line:a},o)=>(0,I.jsxs)(u,{tone:`bad`,action:typeof a==`string`&&(0,I.jsxs)(`button`,{type:`button`,className:`button`,disabled:t===null,onClick:()=>n(te(t??``,e,a)),children:[`Correct line `,e]}),children:[(0,I.jsxs)(`p`,{className:`wrap`,"data-error":`${e}:${r}`,children:[(0,I.jsx)(Y,{line:e,column:r,text:t,onEdit:n}),` `,g(i)]}),typeof a==`string`&&(0,I.jsx)(`pre`,{children:a})]},o))}function J({steps:e,text:t,onEdit:n}){return e.filter(({rejected:e})=>e.length>0).map(e=>(0,I.jsx)(u,{tone:`warn`,children:(0,I.jsxs)(`p`,{className:`wrap`,"data-rejecting":e.line,children:[(0,I.jsx)(Y,{line:e.line,text:t,onEdit:n}),` `,k(e),` rejects `,b(e.rejected.length,`record`),` of the preview. First reason: `,(0,I.jsx)(E,{text:e.rejected[0]?.reason})]})},e.index))}function Y({line:e,column:t,text:n,onEdit:r}){return(0,I.jsxs)(`button`,{type:`button`,className:`name result-key`,title:`Go to this place`,disabled:n===null,onClick:()=>{let i=D(n??``,e,t??1);r({from:i,to:i,insert:``,selection:[i,i]})},children:[`Line `,e,t!==void 0&&`, column ${t}`,`:`]})}var X=({search:e})=>`recipe`in e?e.recipe:void 0;function ie({current:e,next:t}){return e.pathname!==t.pathname||X(e)!==X(t)}function ae({isChanged:e}){let t=i({shouldBlockFn:ie,disabled:!e,withResolver:!0});return t.status===`blocked`?(0,I.jsxs)(f,{title:`Discard your changes?`,onClose:t.reset,children:[(0,I.jsx)(`p`,{children:`The text has changes that are not applied.`}),(0,I.jsx)(d,{children:(0,I.jsx)(`button`,{type:`button`,className:`button danger`,onClick:t.proceed,children:`Discard changes`})})]}):null}var Z=[{id:`count`,title:`Count per minute`,text:`# Replace the topics and fields with your own.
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
`}],oe=s(`/pipelines/-/new`),se=s(`/pipelines/$pipeline/edit`),Q=`Nothing changes until you have reviewed the plan and applied it.`,$=`[A-Za-z0-9_\\-]+`,ce={};function le(){let{recipe:e}=oe.useSearch(),t=Z.find(({id:t})=>t===e)??Z[0],[n,r]=(0,F.useState)(``),i=RegExp(`^${$}$`).test(n);return(0,I.jsxs)(I.Fragment,{children:[(0,I.jsx)(p,{title:`New pipeline`,parent:(0,I.jsx)(a,{to:`/pipelines`,children:`Pipelines`}),summary:Q}),(0,I.jsxs)(`nav`,{className:`controls recipes`,"aria-label":`Recipes`,children:[(0,I.jsx)(`span`,{className:`quiet`,children:`Start from`}),Z.map(({id:e,title:n})=>(0,I.jsx)(a,{className:e===t.id?`button chosen`:`button`,from:`/pipelines/-/new`,search:t=>({...t,recipe:e}),replace:!0,children:n},e))]}),(0,I.jsx)(K,{name:i?n:``,saved:t.text,modules:ce,isNew:!0,children:(0,I.jsx)(ee,{label:`Name`,hint:`Letters, digits, underscore and hyphen`,children:e=>(0,I.jsx)(`input`,{...e,required:!0,pattern:$,autoComplete:`off`,value:n,onChange:e=>r(e.target.value)})})},e)]})}function ue(){let{pipeline:e}=se.useParams(),t=l({...M(e),refetchOnMount:`always`}),n=l({...P(e),refetchOnMount:`always`}),[r,i]=(0,F.useState)(null);return r===null&&t.isSuccess&&t.isFetchedAfterMount&&n.isSuccess&&n.isFetchedAfterMount&&i({text:t.data,modules:n.data.modules}),(0,I.jsxs)(I.Fragment,{children:[(0,I.jsx)(p,{title:`Edit`,parent:(0,I.jsx)(w,{pipeline:e}),documentTitle:[`Edit`,e,`Pipelines`],summary:Q}),r===null?(0,I.jsx)(S,{query:t.isSuccess?n:t,what:`the pipeline`,children:(0,I.jsx)(a,{className:`button`,to:`/pipelines`,children:`All pipelines`})}):(0,I.jsxs)(I.Fragment,{children:[t.data!==r.text&&(0,I.jsx)(u,{tone:`warn`,children:`The pipeline has changed since you opened it. Applying your text undoes that change.`}),(0,I.jsx)(K,{name:e,saved:r.text,modules:{...r.modules,...n.data?.modules},isNew:!1})]})]})}export{ue as EditPipelinePage,le as NewPipelinePage};