import{n as e}from"./rolldown-runtime-WkwZ5CU-.js";import{A as t,C as n,E as r,M as i,h as a,j as o,m as s,v as c}from"./libraries-C4tmFJX5.js";import{$ as l,$n as u,Cr as d,Qn as f,Tt as p,Vt as m,W as h,Wt as g,cn as _,en as v,ft as y,in as b,ln as x,on as S,pr as C,rt as w,sn as T,tn as E,wt as D,yr as O}from"./shared-DJHi2O2-.js";/* empty css                  */import{t as ee}from"./CodeEditor-BzkFdMR3.js";import{n as te,t as ne}from"./printed-iv4dRi38.js";import{t as k}from"./Reason-CB2pmeHm.js";import{r as A}from"./flow-DrMQpa-o.js";import{a as j,c as re,i as ie,l as ae,n as M,o as N,s as oe,u as se}from"./requests-yKdAvOqS.js";import{n as P}from"./EntryRows-DbmCNvZV.js";import{n as ce,t as le}from"./fields-Chda3T8n.js";var F=e(i(),1),I=o(),L=`Could not apply the pipeline`;function ue({draft:e,plan:r,isNew:i,onClose:a}){let{name:o}=e,s=t(),l=c(),[u,d]=(0,F.useState)(!1),[f,m]=(0,F.useState)(!1),h=async()=>(f||await M(o,`pause`),m(!0),await j(e,{replay:!1}),M(o,`replay`)),g=n({mutationFn:()=>u?h():j(e,{replay:r.needs_replay}),onSuccess:()=>s.invalidateQueries({refetchType:`none`})}),_=()=>g.mutate(void 0,{onSuccess:()=>void l({to:`/pipelines/$pipeline`,params:{pipeline:o},ignoreBlocker:!0})}),v=g.isPending||g.isSuccess;return i&&r.action!==`create`?(0,I.jsxs)(D,{title:`The name is taken`,onClose:a,children:[(0,I.jsxs)(`p`,{children:[`A pipeline named `,(0,I.jsx)(`b`,{className:`wrap`,children:o}),` exists already. Choose another name, or edit that pipeline.`]}),(0,I.jsx)(`form`,{method:`dialog`,className:`controls`,children:(0,I.jsx)(`button`,{type:`submit`,className:`button primary`,children:`Back to the text`})})]}):r.needs_replay||r.loses_state.length>0?(0,I.jsxs)(w,{title:`Apply and lose state`,name:o,action:r.needs_replay?`Apply and replay`:`Apply`,failure:L,error:g.error,isPending:v,details:(0,I.jsx)(R,{plan:r}),onConfirm:_,onClose:a,children:[`This change cannot keep the state.`,r.needs_replay&&` Every step starts empty, and the input is read again. The new results follow the earlier ones.`]}):u?(0,I.jsxs)(w,{title:`Apply and replay`,name:o,action:`Apply and replay`,failure:`Could not apply and replay the pipeline`,error:g.error,isPending:v,details:g.isError&&f&&(0,I.jsx)(b,{tone:`warn`,children:`The pipeline has been paused, and may have the new text. Try again to finish.`}),onConfirm:_,onClose:a,children:[`This discards the state of every step and begins again at the pipeline's `,(0,I.jsx)(`code`,{children:`start`}),`, even if it is paused. Input that has been deleted is missing from the new results, and `,(0,I.jsx)(`code`,{children:`start: latest`}),` skips all that is there now. Earlier results are kept, and the new ones follow them, so consumers get both.`]}):(0,I.jsxs)(D,{title:`Plan`,onClose:a,children:[(0,I.jsx)(`p`,{children:de(r)}),(0,I.jsx)(R,{plan:r}),g.isError&&(0,I.jsx)(S,{error:g.error,title:L}),(0,I.jsxs)(p,{children:[r.action===`update`&&(0,I.jsx)(`button`,{type:`button`,className:`button`,disabled:v,onClick:()=>d(!0),children:`Apply and replay`}),(0,I.jsx)(`button`,{type:`button`,className:`button primary`,disabled:v,onClick:_,children:`Apply`})]})]})}function de({action:e}){return e===`create`?`This creates the pipeline and starts it.`:e===`none`?`Nothing changes in how the pipeline runs.`:`This changes the pipeline. Its state and positions are kept.`}function R({plan:{action:e,changes:t,loses_state:n,create_topics:r,warnings:i}}){let a=r.map(({name:e,partitions:t,internal:n})=>`\`${e}\` with ${d(t,`partition`)}${n?` (internal)`:``}`);return(0,I.jsxs)(`div`,{className:`plan`,"data-plan":e,children:[(0,I.jsx)(z,{title:`State that is lost`,items:n}),(0,I.jsx)(z,{title:`Changes`,items:t}),(0,I.jsx)(z,{title:`New topics`,items:a}),[...new Set(i)].map(e=>(0,I.jsx)(b,{tone:`warn`,children:v(e)},e))]})}function z({title:e,items:t}){return t.length===0?null:(0,I.jsxs)(I.Fragment,{children:[(0,I.jsx)(`h3`,{children:e}),(0,I.jsx)(`ul`,{children:[...new Set(t)].map(e=>(0,I.jsx)(`li`,{children:v(e)},e))})]})}var fe=/^ +at .*\bscript:(\d+)\)?$/m;function B(e){let t=new Map;for(let{reason:n}of e.rejected){let r=Number(fe.exec(n)?.[1]??e.line);t.has(r)||t.set(r,{line:r,message:n})}return[...t.values()]}function pe(e){let t=e.filter(({record:e})=>e.window).length,n=e.length-t;return[n>0&&d(n,`record`),t>0&&d(t,`window`)].filter(Boolean).join(` and `)}var me=36,V=e=>(0,I.jsx)(P,{payload:e===null?{kind:`null`,text:``}:{kind:`text`,text:e}});function H({label:e,rows:t,isWindowed:n,below:r}){let i=[{header:`Key`,className:`mono wrap`,cell:({key:e})=>V(e)},{header:n?`Window start`:`Time`,className:`fit under`,cell:({start:e})=>e===null?`–`:(0,I.jsx)(_,{millis:e})}],a=t.some(({value:e})=>e!==null&&e.length>me);return a||i.push({header:`Value`,className:`full mono wrap`,cell:({value:e})=>V(e)}),(0,I.jsx)(g,{label:e,columns:i,rows:t,rowKey:({id:e})=>e,marks:({key:e,value:t})=>({"data-key":e??void 0,"data-value":t??`null`}),below:a?e=>(0,I.jsxs)(I.Fragment,{children:[(0,I.jsx)(`div`,{className:`mono wrap`,children:V(e.value)}),r?.(e)]}):r})}var he=[[`3`,`3 records`],[`10`,`10 records`],[`100`,`100 records`]];function ge({preview:{warnings:e,input:t,steps:n}}){let[r,i]=(0,F.useState)(`3`);return(0,I.jsxs)(`div`,{className:`samples`,children:[[...new Set(e)].map(e=>(0,I.jsx)(b,{tone:`warn`,children:(0,I.jsx)(`span`,{className:`wrap`,children:v(e)})},e)),n.map(e=>e.logs.length>0&&(0,I.jsx)(_e,{step:e},e.index)),t.length===0?(0,I.jsx)(E,{children:`The input has no records to try the steps on. Produce some, and they appear here.`}):(0,I.jsxs)(I.Fragment,{children:[(0,I.jsx)(C,{label:`Records shown for each step`,value:r,options:he,onChange:i}),(0,I.jsx)(U,{id:`input`,title:`Input`,records:t,rejected:[],limit:Number(r)}),n.map(e=>(0,I.jsx)(U,{id:String(e.index),title:`After ${A(e)}, line ${e.line}`,records:e.records,rejected:e.rejected,limit:Number(r)},e.index))]})]})}function U({id:e,title:t,records:n,rejected:r,limit:i}){let a=r.slice(0,i).map(({reason:e,record:t},n)=>Object.assign(W(t,n),{reason:e})),o=n.some(({window:e})=>e);return(0,I.jsxs)(`div`,{"data-sample":e,"data-records":n.length,"data-rejected":r.length,children:[(0,I.jsxs)(`div`,{className:`controls`,children:[(0,I.jsx)(`h3`,{className:`wrap`,children:t}),(0,I.jsx)(`span`,{className:`quiet`,children:d(n.length,`record`)}),r.length>0&&(0,I.jsxs)(x,{tone:`warn`,children:[O(r.length),` rejected`]})]}),n.length>0&&(0,I.jsx)(H,{label:t,rows:n.slice(0,i).map(W),isWindowed:o}),o&&e!==`input`&&(0,I.jsx)(`p`,{className:`footnote`,children:`These windows have only the preview's input, so they can lack older records.`}),a.length>0&&(0,I.jsx)(H,{label:`${t}: rejected`,rows:a,isWindowed:r.some(({record:e})=>e.window),below:({reason:e})=>(0,I.jsx)(`span`,{className:`wrap`,children:(0,I.jsxs)(x,{tone:`warn`,children:[`Rejected: `,(0,I.jsx)(k,{text:e})]})})})]})}function _e({step:e}){let t=`Printed by ${A(e)}, line ${e.line}`;return(0,I.jsxs)(`div`,{className:`printed`,"data-printed":e.index,children:[(0,I.jsx)(`h3`,{className:`wrap`,children:t}),(0,I.jsx)(`pre`,{role:`group`,"aria-label":t,tabIndex:0,children:ne(e.logs)})]})}function W({key:e,value:t,timestamp_ms:n,window:r},i){return{id:i,key:e??null,value:t??null,start:r?.start_ms??n??null}}function ve(e,t){let n=r(oe).data,i=G(),a=/^from: +["']?([\w.-]+)/m.exec(e)?.[1],o=r(N(i.find(e=>e===a))).data??[];return{schema:n,topics:i,samples:[o.length>0?o:t?.input??[],...(t?.steps??[]).map(({records:e})=>e)]}}function G(){return(r(l()).data?.topics??[]).filter(({internal:e})=>!e).map(({name:e})=>e)}var K=/\bexport\s+default\b/;function q({name:e,saved:t,modules:i,isNew:a,children:o}){let[s,c]=(0,F.useState)(t),l=(0,F.useRef)(null),d=r(ie({name:h(e),text:h(s),modules:i})),f=d.data?.preview,[p,m]=(0,F.useState)();f?.errors.length===0&&p!==d.data&&m(d.data);let g=ve(s,p?.preview),_=K.test(s)&&!K.test(p?.text??``),v=h(d.isFetching)&&d.isFetching&&_,y=n({mutationFn:e=>j(e,{dry_run:!0})}),x=d.data?.text===s,C=y.variables?.text===s&&y.variables.name===e,w=C?ae(y.error):[],D=w.length>0?w:f?.errors??[],O=w.length>0||x;return(0,I.jsxs)(I.Fragment,{children:[(0,I.jsxs)(`div`,{className:`split even`,"data-preview":x?`current`:`stale`,children:[(0,I.jsxs)(`form`,{className:`draft`,onSubmit:t=>{t.preventDefault(),y.isPending||y.mutate({name:e,text:s,modules:i})},children:[o,(0,I.jsx)(ee,{ref:l,language:`pipeline`,label:`Text`,value:s,errors:O?D:[],warnings:x?f?.steps.flatMap(B):[],vocabulary:g,onChange:e=>{c(e),y.reset()}}),(0,I.jsxs)(`div`,{"aria-live":`polite`,children:[(0,I.jsx)(ye,{errors:D,isCurrent:O,editor:l}),(0,I.jsx)(be,{steps:f?.steps??[],isCurrent:x,editor:l})]}),C&&y.isError&&w.length===0&&(0,I.jsx)(S,{error:y.error,title:`Could not plan the pipeline`}),(0,I.jsxs)(`p`,{className:`controls`,children:[(0,I.jsx)(`button`,{type:`submit`,className:`button primary`,"aria-disabled":y.isPending,children:`Review the plan`}),w.length>0&&(0,I.jsx)(`span`,{className:`bad`,role:`alert`,children:`Correct the errors first.`})]})]}),(0,I.jsxs)(u,{title:`Preview`,summary:`The latest input records after each step. Nothing is written.`,children:[(0,I.jsx)(T,{query:d,what:`the preview`}),v&&(0,I.jsx)(b,{children:`Starting the script. For its first one, a node compiles the JavaScript interpreter, which takes some seconds.`}),f!==void 0&&f.errors.length>0&&(0,I.jsx)(E,{children:p===void 0?`Records appear when the text has no errors.`:`This preview is of the last text without errors.`}),p!==void 0&&(0,I.jsx)(ge,{preview:p.preview})]})]}),C&&y.isSuccess&&(0,I.jsx)(ue,{draft:y.variables,plan:y.data,isNew:a,onClose:()=>y.reset()}),(0,I.jsx)(te,{isChanged:s!==t})]})}function ye({errors:e,isCurrent:t,editor:n}){return e.map(({line:e,column:r,message:i,corrected_line:a},o)=>(0,I.jsxs)(b,{tone:`bad`,action:typeof a==`string`&&(0,I.jsxs)(`button`,{type:`button`,className:`button`,disabled:!t,onClick:()=>n.current?.replaceLine(e,a),children:[`Correct line `,e]}),children:[(0,I.jsxs)(`p`,{className:`wrap`,"data-error":`${e}:${r}`,children:[(0,I.jsx)(J,{line:e,column:r,isCurrent:t,editor:n}),` `,v(i)]}),typeof a==`string`&&(0,I.jsx)(`pre`,{children:a})]},o))}function be({steps:e,isCurrent:t,editor:n}){return e.map(e=>{let[r]=B(e);return r===void 0?null:(0,I.jsx)(b,{tone:`warn`,children:(0,I.jsxs)(`p`,{className:`wrap`,"data-rejecting":e.line,children:[(0,I.jsx)(J,{line:r.line,isCurrent:t,editor:n}),` `,A(e),` rejects`,` `,pe(e.rejected),` of the preview. First reason: `,(0,I.jsx)(k,{text:r.message})]})},e.index)})}function J({line:e,column:t,isCurrent:n,editor:r}){return(0,I.jsxs)(`button`,{type:`button`,className:`name result-key`,title:`Go to this place`,disabled:!n,onClick:()=>r.current?.goTo({line:e,column:t}),children:[`Line `,e,t!==void 0&&`, column ${t}`,`:`]})}var xe=`total`,Se=/(^|_)(id|at|ts|ms|date|time|timestamp)$/i;function Y(e,t,n){let r=le(n),i=[...r.keys()].filter(e=>/^[\p{L}\p{N}_ ().-]+$/u.test(e));return e.replaceAll(/(?<=value|json\(\))\.(total|country|customer)\b/g,(e,t)=>{let n=i.filter(e=>r.get(e)===(t===xe?`number`:`string`)),a=n.find(e=>!Se.test(e))??n[0];return r.has(t)||a===void 0?e:ce(a)?`.${a}`:`["${a}"]`}).replaceAll(/(?<=^ *(?:from|to): ).*/gm,e=>Ce(e.replace(/orders?/,t)))}function Ce(e){return/^[a-z]/i.test(e)&&!/^(true|false|null)$/i.test(e)?e:JSON.stringify(e)}var X=[{id:`count`,title:`Count per minute`,text:`# Replace the topics and fields with your own.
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
`},{id:`daily`,title:`Daily totals`,text:`# At the end of a file, "Close windows" on the pipeline's page writes the last day.
from: orders
steps:
  - key: value.country
  - aggregate:
      name: per-day
      window: { type: calendar, unit: day, time_zone: UTC }
      emit: final
      fields:
        orders: count()
        revenue: sum(value.total)
to: orders-per-day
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
`},{id:`script`,title:`Script`,text:`# The result is the new value. Return nothing to drop the record.
from: orders
steps:
  - script: |
      export default (record) => {
        const amount = record.value.total;
        console.log("amount:", amount);

        return { ...record.value, large: amount >= 100 };
      };
to: labeled-orders
`},{id:`script-state`,title:`Script with state`,text:`# Each key has its own state, which is at first an empty object.
from: orders
steps:
  - key: value.customer
  - script:
      name: change
      state: true
      code: |
        export default (record, state) => {
          const amount = record.value.total;
          const change = amount - (state.previous ?? amount);
          state.previous = amount;

          return { ...record.value, change };
        };
to: order-changes
`},{id:`aggregator`,title:`Aggregator in JavaScript`,text:`# Computes a result for each key and day. Try console.log anywhere.
from: orders
steps:
  - key: value.country
  - aggregate:
      name: mean
      window: { type: calendar, unit: day, time_zone: UTC }
      emit: update
      code: |
        import { aggregator } from "millstream";

        export default aggregator({
          name: "mean",
          // Takes from a record what fold needs.
          read: (row) => row.json().total,
          // A window starts with this.
          begin: () => ({ count: 0, sum: 0 }),
          // Adds one record to its window.
          fold: ({ count, sum }, amount) => {
            if (amount == null) return { count, sum };
            return { count: count + 1, sum: sum + amount };
          },
          // Combines two parts of a window.
          merge: (left, right) => ({
            count: left.count + right.count,
            sum: left.sum + right.sum,
          }),
          // Writes the window's result. Its key is bytes: see toText.
          fire: (window, { count, sum }, output) => {
            const result = { mean: sum / count, count };
            output.emit(window.key, JSON.stringify(result));
          },
        });
to: order-means
`}],Z=s(`/pipelines/-/new`),we=s(`/pipelines/$pipeline/edit`),Q=`Nothing changes until you have reviewed the plan and applied it.`,$=`[A-Za-z0-9_\\-]+`,Te={};function Ee(){let e=r(l()),t=G(),[n,i]=(0,F.useState)();return n===void 0&&!e.isFetching&&i(t),(0,I.jsxs)(I.Fragment,{children:[(0,I.jsx)(f,{title:`New pipeline`,parent:(0,I.jsx)(a,{to:`/pipelines`,children:`Pipelines`}),summary:Q}),n===void 0?(0,I.jsx)(T,{query:e,what:`the topics`}):(0,I.jsx)(De,{onlyTopic:n.length===1?n[0]:void 0})]})}function De({onlyTopic:e}){let{recipe:t,topic:n=e,name:i=``,text:o}=Z.useSearch(),s=X.find(({id:e})=>e===t)??X[0],[c,l]=(0,F.useState)(i),u=RegExp(`^${$}$`).test(c),d=r(N(o===void 0?n:void 0)),f=o??(n===void 0?s.text:d.data&&Y(s.text,n,d.data));return(0,I.jsxs)(I.Fragment,{children:[(0,I.jsx)(Oe,{fallback:e??``}),(0,I.jsxs)(`nav`,{className:`controls recipes`,"aria-label":`Recipes`,children:[(0,I.jsx)(`span`,{className:`quiet`,children:`Start from`}),X.map(({id:e,title:t})=>(0,I.jsx)(a,{className:e===s.id&&o===void 0?`button chosen`:`button`,from:`/pipelines/-/new`,search:t=>({...t,recipe:e,text:void 0}),replace:!0,children:t},e))]}),f===void 0?(0,I.jsx)(T,{query:d,what:`the topic's records`}):(0,I.jsx)(q,{name:u?c:``,saved:f,modules:Te,isNew:!0,children:(0,I.jsx)(y,{label:`Name`,hint:`Letters, digits, underscore and hyphen`,children:e=>(0,I.jsx)(`input`,{...e,required:!0,pattern:$,autoComplete:`off`,value:c,onChange:e=>l(e.target.value)})})},f)]})}function Oe({fallback:e}){let{topic:t=e}=Z.useSearch(),n=Z.useNavigate(),r=new Set([e,...G(),t]),i=e=>n({search:t=>({...t,topic:e||void 0,text:void 0}),replace:!0});return(0,I.jsx)(`div`,{className:`recipe-topic`,children:(0,I.jsx)(y,{label:`Fit the recipes to a topic`,children:e=>(0,I.jsx)(`select`,{...e,value:t,onChange:e=>void i(e.target.value),children:Array.from(r,e=>(0,I.jsx)(`option`,{value:e,children:e||`None`},e))})})})}function ke(){let{pipeline:e}=we.useParams(),t=r({...se(e),refetchOnMount:`always`}),n=r({...re(e),refetchOnMount:`always`}),[i,o]=(0,F.useState)(null);return i===null&&t.isSuccess&&t.isFetchedAfterMount&&n.isSuccess&&n.isFetchedAfterMount&&o({text:t.data,modules:n.data.modules}),(0,I.jsxs)(I.Fragment,{children:[(0,I.jsx)(f,{title:`Edit`,parent:(0,I.jsx)(m,{pipeline:e}),documentTitle:[`Edit`,e,`Pipelines`],summary:Q}),i===null?(0,I.jsx)(T,{query:t.isSuccess?n:t,what:`the pipeline`,children:(0,I.jsx)(a,{className:`button`,to:`/pipelines`,children:`All pipelines`})}):(0,I.jsxs)(I.Fragment,{children:[t.data!==i.text&&(0,I.jsx)(b,{tone:`warn`,children:`The pipeline has changed since you opened it. Applying your text undoes that change.`}),(0,I.jsx)(q,{name:e,saved:i.text,modules:{...i.modules,...n.data?.modules},isNew:!1})]})]})}export{ke as EditPipelinePage,Ee as NewPipelinePage};