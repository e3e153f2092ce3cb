import{n as e}from"./rolldown-runtime-WkwZ5CU-.js";import{D as t,E as n,O as r,S as i,a,b as o,g as s,m as c,p as l}from"./libraries-DxhiRl5c.js";import{$n as u,Gt as d,Ht as f,Jt as p,Nn as m,Pn as h,St as g,Vt as _,Xt as v,dt as y,et as b,nr as x,qn as ee,qt as S,tt as C,xt as w}from"./shared-Cl7sWNmK.js";/* empty css                  */import{a as T,i as E,r as D,t as O}from"./CodeArea-CIw1_0iw.js";import{a as k,c as A,i as j,o as M,s as N}from"./requests-Dm6XbbEG.js";import{t as te}from"./Reason-B73ZDDlg.js";import{i as ne,t as P}from"./RecordRows-B63dYVfD.js";var F=e(r(),1),I=t(),L=`Could not apply the pipeline`;function R({draft:e,plan:t,isNew:r,onClose:i}){let{name:a}=e,c=n(),l=s(),u=o({mutationFn:()=>k(e,{replay:t.needs_replay}),onSuccess:()=>c.invalidateQueries({refetchType:`none`})}),d=()=>u.mutate(void 0,{onSuccess:()=>void l({to:`/pipelines/$pipeline`,params:{pipeline:a},ignoreBlocker:!0})}),f=u.isPending||u.isSuccess;return r&&t.action!==`create`?(0,I.jsxs)(w,{title:`The name is taken`,onClose:i,children:[(0,I.jsxs)(`p`,{children:[`A pipeline named `,(0,I.jsx)(`b`,{className:`wrap`,children:a}),` exists already. Choose another name, or edit that pipeline.`]}),(0,I.jsx)(`form`,{method:`dialog`,className:`controls`,children:(0,I.jsx)(`button`,{type:`submit`,className:`button primary`,children:`Back to the text`})})]}):t.needs_replay||t.loses_state.length>0?(0,I.jsxs)(b,{title:`Apply and lose state`,name:a,action:t.needs_replay?`Apply and replay`:`Apply`,failure:L,error:u.error,isPending:f,details:(0,I.jsx)(B,{plan:t}),onConfirm:d,onClose:i,children:[`This change cannot keep the state.`,t.needs_replay&&` Every step starts empty, and the input is read again. The new results follow the earlier ones.`]}):(0,I.jsxs)(w,{title:`Plan`,onClose:i,children:[(0,I.jsx)(`p`,{children:z(t)}),(0,I.jsx)(B,{plan:t}),u.isError&&(0,I.jsx)(S,{error:u.error,title:L}),(0,I.jsx)(g,{children:(0,I.jsx)(`button`,{type:`button`,className:`button primary`,disabled:f,onClick:d,children:`Apply`})})]})}function z({action:e}){return e===`create`?`This creates the pipeline and starts it.`:e===`none`?`Nothing changes in how the pipeline runs.`:`This changes the pipeline. Its state and positions are kept.`}function B({plan:{action:e,changes:t,loses_state:n,create_topics:r,warnings:i}}){let a=r.map(({name:e,partitions:t,internal:n})=>`\`${e}\` with ${x(t,`partition`)}${n?` (internal)`:``}`);return(0,I.jsxs)(`div`,{className:`plan`,"data-plan":e,children:[(0,I.jsx)(V,{title:`State that is lost`,items:n}),(0,I.jsx)(V,{title:`Changes`,items:t}),(0,I.jsx)(V,{title:`New topics`,items:a}),[...new Set(i)].map(e=>(0,I.jsx)(d,{tone:`warn`,children:_(e)},e))]})}function V({title:e,items:t}){return t.length===0?null:(0,I.jsxs)(I.Fragment,{children:[(0,I.jsx)(`h3`,{children:e}),(0,I.jsx)(`ul`,{children:[...new Set(t)].map(e=>(0,I.jsx)(`li`,{children:_(e)},e))})]})}var H=[[`3`,`3 records`],[`10`,`10 records`],[`100`,`100 records`]];function U({preview:{errors:e,warnings:t,input:n,steps:r}}){let[i,a]=(0,F.useState)(`3`);return e.length>0?(0,I.jsx)(f,{children:`Records appear when the text has no errors.`}):(0,I.jsxs)(`div`,{className:`samples`,children:[[...new Set(t)].map(e=>(0,I.jsx)(d,{tone:`warn`,children:(0,I.jsx)(`span`,{className:`wrap`,children:_(e)})},e)),n.length===0?(0,I.jsx)(f,{children:`The input has no records to try the steps on. Produce some, and they appear here.`}):(0,I.jsxs)(I.Fragment,{children:[(0,I.jsx)(ee,{label:`Records shown for each step`,value:i,options:H,onChange:a}),(0,I.jsx)(W,{id:`input`,title:`Input`,records:n,rejected:[],limit:Number(i)}),r.map(e=>(0,I.jsx)(W,{id:String(e.index),title:`After ${ne(e)}, line ${e.line}`,records:e.records,rejected:e.rejected,limit:Number(i)},e.index))]})]})}function W({id:e,title:t,records:n,rejected:r,limit:i}){let a=r.slice(0,i).map(({reason:e,record:t},n)=>Object.assign(G(t,n),{reason:e}));return(0,I.jsxs)(`div`,{"data-sample":e,"data-records":n.length,"data-rejected":r.length,children:[(0,I.jsxs)(`div`,{className:`controls`,children:[(0,I.jsx)(`h3`,{className:`wrap`,children:t}),(0,I.jsx)(`span`,{className:`quiet`,children:x(n.length,`record`)}),r.length>0&&(0,I.jsxs)(v,{tone:`warn`,children:[u(r.length),` rejected`]})]}),n.length>0&&(0,I.jsx)(P,{label:t,rows:n.slice(0,i).map(G),isWindowed:n.some(({window:e})=>e)}),a.length>0&&(0,I.jsx)(P,{label:`${t}: rejected`,rows:a,isWindowed:r.some(({record:e})=>e.window),below:({reason:e})=>(0,I.jsx)(`span`,{className:`wrap`,children:(0,I.jsxs)(v,{tone:`warn`,children:[`Rejected: `,(0,I.jsx)(te,{text:e})]})})})]})}function G({key:e,value:t,timestamp_ms:n,window:r},i){return{id:i,key:e??null,value:t??null,start:r?.start_ms??n??null}}var K=400;function q({name:e,saved:t,modules:n,isNew:r,children:a}){let[s,c]=(0,F.useState)(t),l=(0,F.useRef)(null),u=i(j({name:J(e),text:J(s),modules:n})),d=u.data?.preview,f=o({mutationFn:e=>k(e,{dry_run:!0})}),m=u.data?.text===s,g=f.variables?.text===s&&f.variables.name===e,_=g?N(f.error):[],v=_.length>0?_:d?.errors??[],y=_.length>0||m;return(0,I.jsxs)(I.Fragment,{children:[(0,I.jsxs)(`div`,{className:`split even`,"data-preview":m?`current`:`stale`,children:[(0,I.jsxs)(`form`,{className:`draft`,onSubmit:t=>{t.preventDefault(),f.isPending||f.mutate({name:e,text:s,modules:n})},children:[a,(0,I.jsx)(O,{ref:l,label:`Text`,text:s,errors:y?v:[],onChange:e=>{c(e),f.reset()}}),(0,I.jsx)(`div`,{"aria-live":`polite`,children:(0,I.jsx)(Y,{errors:v,text:y?s:null,onEdit:e=>{l.current!==null&&D(l.current,e)}})}),g&&f.isError&&_.length===0&&(0,I.jsx)(S,{error:f.error,title:`Could not plan the pipeline`}),(0,I.jsxs)(`p`,{className:`controls`,children:[(0,I.jsx)(`button`,{type:`submit`,className:`button primary`,"aria-disabled":f.isPending,children:`Review the plan`}),_.length>0&&(0,I.jsx)(`span`,{className:`bad`,role:`alert`,children:`Correct the errors first.`})]})]}),(0,I.jsxs)(h,{title:`Preview`,summary:`The latest input records after each step. Nothing is written.`,children:[(0,I.jsx)(p,{query:u,what:`the preview`}),d!==void 0&&(0,I.jsx)(U,{preview:d})]})]}),g&&f.isSuccess&&(0,I.jsx)(R,{draft:f.variables,plan:f.data,isNew:r,onClose:()=>f.reset()}),(0,I.jsx)(ie,{isChanged:s!==t})]})}function J(e){let[t,n]=(0,F.useState)(e);return(0,F.useEffect)(()=>{let t=setTimeout(()=>n(e),K);return()=>clearTimeout(t)},[e]),t}function Y({errors:e,text:t,onEdit:n}){return e.map(({line:e,column:r,message:i,corrected_line:a},o)=>(0,I.jsxs)(d,{tone:`bad`,action:typeof a==`string`&&(0,I.jsxs)(`button`,{type:`button`,className:`button`,disabled:t===null,onClick:()=>n(T(t??``,e,a)),children:[`Correct line `,e]}),children:[(0,I.jsxs)(`p`,{className:`wrap`,"data-error":`${e}:${r}`,children:[(0,I.jsxs)(`button`,{type:`button`,className:`name result-key`,title:`Go to this place`,disabled:t===null,onClick:()=>{let i=E(t??``,e,r);n({from:i,to:i,insert:``,selection:[i,i]})},children:[`Line `,e,`, column `,r,`:`]}),` `,_(i)]}),typeof a==`string`&&(0,I.jsx)(`pre`,{children:a})]},o))}var X=({search:e})=>`recipe`in e?e.recipe:void 0;function re({current:e,next:t}){return e.pathname!==t.pathname||X(e)!==X(t)}function ie({isChanged:e}){let t=a({shouldBlockFn:re,disabled:!e,withResolver:!0});return t.status===`blocked`?(0,I.jsxs)(w,{title:`Discard your changes?`,onClose:t.reset,children:[(0,I.jsx)(`p`,{children:`The text has changes that are not applied.`}),(0,I.jsx)(g,{children:(0,I.jsx)(`button`,{type:`button`,className:`button danger`,onClick:t.proceed,children:`Discard changes`})})]}):null}var Z=[{id:`count`,title:`Count per minute`,text:`# Replace the topics and fields with your own.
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
`}],ae=l(`/pipelines/-/new`),oe=l(`/pipelines/$pipeline/edit`),Q=`Nothing changes until you have reviewed the plan and applied it.`,$=`[A-Za-z0-9_\\-]+`,se={};function ce(){let{recipe:e}=ae.useSearch(),t=Z.find(({id:t})=>t===e)??Z[0],[n,r]=(0,F.useState)(``),i=RegExp(`^${$}$`).test(n);return(0,I.jsxs)(I.Fragment,{children:[(0,I.jsx)(m,{title:`New pipeline`,parent:(0,I.jsx)(c,{to:`/pipelines`,children:`Pipelines`}),summary:Q}),(0,I.jsxs)(`nav`,{className:`controls recipes`,"aria-label":`Recipes`,children:[(0,I.jsx)(`span`,{className:`quiet`,children:`Start from`}),Z.map(({id:e,title:n})=>(0,I.jsx)(c,{className:e===t.id?`button chosen`:`button`,from:`/pipelines/-/new`,search:t=>({...t,recipe:e}),replace:!0,children:n},e))]}),(0,I.jsx)(q,{name:i?n:``,saved:t.text,modules:se,isNew:!0,children:(0,I.jsx)(C,{label:`Name`,hint:`Letters, digits, underscore and hyphen`,children:e=>(0,I.jsx)(`input`,{...e,required:!0,pattern:$,autoComplete:`off`,value:n,onChange:e=>r(e.target.value)})})},e)]})}function le(){let{pipeline:e}=oe.useParams(),t=i({...A(e),refetchOnMount:`always`}),n=i({...M(e),refetchOnMount:`always`}),[r,a]=(0,F.useState)(null);return r===null&&t.isSuccess&&t.isFetchedAfterMount&&n.isSuccess&&n.isFetchedAfterMount&&a({text:t.data,modules:n.data.modules}),(0,I.jsxs)(I.Fragment,{children:[(0,I.jsx)(m,{title:`Edit`,parent:(0,I.jsx)(y,{pipeline:e}),documentTitle:[`Edit`,e,`Pipelines`],summary:Q}),r===null?(0,I.jsx)(p,{query:t.isSuccess?n:t,what:`the pipeline`,children:(0,I.jsx)(c,{className:`button`,to:`/pipelines`,children:`All pipelines`})}):(0,I.jsxs)(I.Fragment,{children:[t.data!==r.text&&(0,I.jsx)(d,{tone:`warn`,children:`The pipeline has changed since you opened it. Applying your text undoes that change.`}),(0,I.jsx)(q,{name:e,saved:r.text,modules:{...r.modules,...n.data?.modules},isNew:!1})]})]})}export{le as EditPipelinePage,ce as NewPipelinePage};